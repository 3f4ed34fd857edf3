using System.Buffers.Text;
using System.Security.Claims;
using Microsoft.AspNetCore.Identity;

namespace RaftKv.Identity;

/// <content>Members that read or change only the object. <see cref="UserManager{TUser}"/> updates the user after a change.</content>
internal sealed partial class UserStore<TUser, TRole>
    : IUserPasswordStore<TUser>, IUserSecurityStampStore<TUser>, IUserPhoneNumberStore<TUser>, IUserLockoutStore<TUser>, IUserTwoFactorStore<TUser>,
        IUserAuthenticatorKeyStore<TUser>, IUserTwoFactorRecoveryCodeStore<TUser>, IUserAuthenticationTokenStore<TUser>
{
    public Task<string> GetUserIdAsync(TUser user, CancellationToken _) => Task.FromResult(user.Id);

    public Task<string?> GetUserNameAsync(TUser user, CancellationToken _) => Task.FromResult(user.UserName);

    public Task SetUserNameAsync(TUser user, string? value, CancellationToken _) => Task.FromResult(user.UserName = value);

    public Task<string?> GetNormalizedUserNameAsync(TUser user, CancellationToken _) => Task.FromResult(user.NormalizedUserName);

    public Task SetNormalizedUserNameAsync(TUser user, string? value, CancellationToken _) => Task.FromResult(user.NormalizedUserName = value);

    public Task<string?> GetPasswordHashAsync(TUser user, CancellationToken _) => Task.FromResult(user.PasswordHash);

    public Task SetPasswordHashAsync(TUser user, string? value, CancellationToken _) => Task.FromResult(user.PasswordHash = value);

    public Task<string?> GetEmailAsync(TUser user, CancellationToken _) => Task.FromResult(user.Email);

    public Task SetEmailAsync(TUser user, string? value, CancellationToken _) => Task.FromResult(user.Email = value);

    public Task<string?> GetNormalizedEmailAsync(TUser user, CancellationToken _) => Task.FromResult(user.NormalizedEmail);

    public Task SetNormalizedEmailAsync(TUser user, string? value, CancellationToken _) => Task.FromResult(user.NormalizedEmail = value);

    public Task<bool> GetEmailConfirmedAsync(TUser user, CancellationToken _) => Task.FromResult(user.EmailConfirmed);

    public Task SetEmailConfirmedAsync(TUser user, bool value, CancellationToken _) => Task.FromResult(user.EmailConfirmed = value);

    public Task<string?> GetPhoneNumberAsync(TUser user, CancellationToken _) => Task.FromResult(user.PhoneNumber);

    public Task SetPhoneNumberAsync(TUser user, string? value, CancellationToken _) => Task.FromResult(user.PhoneNumber = value);

    public Task<bool> GetPhoneNumberConfirmedAsync(TUser user, CancellationToken _) => Task.FromResult(user.PhoneNumberConfirmed);

    public Task SetPhoneNumberConfirmedAsync(TUser user, bool value, CancellationToken _) => Task.FromResult(user.PhoneNumberConfirmed = value);

    public Task<bool> GetTwoFactorEnabledAsync(TUser user, CancellationToken _) => Task.FromResult(user.TwoFactorEnabled);

    public Task SetTwoFactorEnabledAsync(TUser user, bool value, CancellationToken _) => Task.FromResult(user.TwoFactorEnabled = value);

    public Task<bool> GetLockoutEnabledAsync(TUser user, CancellationToken _) => Task.FromResult(user.LockoutEnabled);

    public Task SetLockoutEnabledAsync(TUser user, bool value, CancellationToken _) => Task.FromResult(user.LockoutEnabled = value);

    public Task<DateTimeOffset?> GetLockoutEndDateAsync(TUser user, CancellationToken _) =>
        Task.FromResult(new[] { user.LockoutEnd, failures.FindLockoutEnd(Customer, user, options.Lockout) }.Max());

    public Task SetLockoutEndDateAsync(TUser user, DateTimeOffset? value, CancellationToken _) => Task.FromResult(user.LockoutEnd = value);

    public Task<string?> GetSecurityStampAsync(TUser user, CancellationToken _) =>
        Task.FromResult(Customer is not null && user.SecurityStamp is { } stamp ? TenantStamps.Bind(stamp, Customer) : user.SecurityStamp);

    public Task SetSecurityStampAsync(TUser user, string value, CancellationToken _) =>
        Task.FromResult(user.SecurityStamp = Customer is null ? value : TenantStamps.Renew(user.SecurityStamp, value));

    public Task<string?> GetAuthenticatorKeyAsync(TUser user, CancellationToken _) => Task.FromResult(user.AuthenticatorKey);

    public Task SetAuthenticatorKeyAsync(TUser user, string value, CancellationToken _) => Task.FromResult(user.AuthenticatorKey = value);

    public Task<bool> HasPasswordAsync(TUser user, CancellationToken _) => Task.FromResult(user.PasswordHash is not null);

    public Task<int> GetAccessFailedCountAsync(TUser user, CancellationToken _) => Task.FromResult(user.AccessFailedCount);

    public Task<int> IncrementAccessFailedCountAsync(TUser user, CancellationToken _)
    {
        failures.Add(Customer, user, options.Lockout);
        return Task.FromResult(++user.AccessFailedCount);
    }

    public Task ResetAccessFailedCountAsync(TUser user, CancellationToken _) => Task.FromResult(user.AccessFailedCount = 0);

    public Task<int> CountCodesAsync(TUser user, CancellationToken _) => Task.FromResult(user.RecoveryCodes.Count);

    public Task ReplaceCodesAsync(TUser user, IEnumerable<string> codes, CancellationToken _) => Task.FromResult(user.RecoveryCodes = [.. codes]);

    public Task<bool> RedeemCodeAsync(TUser user, string code, CancellationToken _) => Task.FromResult(user.RecoveryCodes.Remove(code));

    public Task<IList<Claim>> GetClaimsAsync(TUser user, CancellationToken _) =>
        Task.FromResult<IList<Claim>>([.. user.Claims.Select(claim => claim.ToClaim())]);

    public Task AddClaimsAsync(TUser user, IEnumerable<Claim> claims, CancellationToken _) =>
        Task.FromResult(user.Claims = [.. user.Claims, .. claims.Select(RaftKvClaim.Of)]);

    public Task ReplaceClaimAsync(TUser user, Claim claim, Claim newClaim, CancellationToken _) =>
        Task.FromResult(user.Claims = [.. user.Claims.Select(own => own.Matches(claim) ? RaftKvClaim.Of(newClaim) : own)]);

    public Task RemoveClaimsAsync(TUser user, IEnumerable<Claim> claims, CancellationToken _) =>
        Task.FromResult(user.Claims = [.. user.Claims.Where(own => !claims.Any(own.Matches))]);

    public Task<IList<UserLoginInfo>> GetLoginsAsync(TUser user, CancellationToken _) =>
        Task.FromResult<IList<UserLoginInfo>>([.. user.Logins.Select(login => new UserLoginInfo(login.Provider, login.Key, login.DisplayName))]);

    public Task AddLoginAsync(TUser user, UserLoginInfo login, CancellationToken _) => Task.FromResult(user.Logins =
    [
        .. OtherLogins(user, login.LoginProvider, login.ProviderKey),
        new() { Provider = login.LoginProvider, Key = login.ProviderKey, DisplayName = login.ProviderDisplayName },
    ]);

    public Task RemoveLoginAsync(TUser user, string provider, string key, CancellationToken _) =>
        Task.FromResult(user.Logins = [.. OtherLogins(user, provider, key)]);

    public Task<string?> GetTokenAsync(TUser user, string provider, string name, CancellationToken _) =>
        Task.FromResult(user.Tokens.FirstOrDefault(token => (token.Provider, token.Name) == (provider, name))?.Value);

    public Task SetTokenAsync(TUser user, string provider, string name, string? value, CancellationToken _) =>
        Task.FromResult(user.Tokens = [.. OtherTokens(user, provider, name), new() { Provider = provider, Name = name, Value = value }]);

    public Task RemoveTokenAsync(TUser user, string provider, string name, CancellationToken _) =>
        Task.FromResult(user.Tokens = [.. OtherTokens(user, provider, name)]);

    public Task<IList<UserPasskeyInfo>> GetPasskeysAsync(TUser user, CancellationToken _) =>
        Task.FromResult<IList<UserPasskeyInfo>>([.. user.Passkeys.Select(InfoOf)]);

    public Task AddOrUpdatePasskeyAsync(TUser user, UserPasskeyInfo passkey, CancellationToken _) =>
        Task.FromResult(user.Passkeys = [.. OtherPasskeys(user, passkey.CredentialId), PasskeyOf(passkey)]);

    public Task RemovePasskeyAsync(TUser user, byte[] credentialId, CancellationToken _) =>
        Task.FromResult(user.Passkeys = [.. OtherPasskeys(user, credentialId)]);

    private static IEnumerable<RaftKvLogin> OtherLogins(TUser user, string provider, string key) =>
        user.Logins.Where(login => (login.Provider, login.Key) != (provider, key));

    private static IEnumerable<RaftKvUserToken> OtherTokens(TUser user, string provider, string name) =>
        user.Tokens.Where(token => (token.Provider, token.Name) != (provider, name));

    private static IEnumerable<RaftKvPasskey> OtherPasskeys(TUser user, byte[] credentialId) =>
        user.Passkeys.Where(passkey => passkey.Id != Base64Url.EncodeToString(credentialId));

    private static RaftKvPasskey PasskeyOf(UserPasskeyInfo info) => new()
    {
        Id = Base64Url.EncodeToString(info.CredentialId),
        Data = new()
        {
            PublicKey = info.PublicKey,
            Name = info.Name,
            CreatedAt = info.CreatedAt,
            SignCount = info.SignCount,
            Transports = info.Transports,
            IsUserVerified = info.IsUserVerified,
            IsBackupEligible = info.IsBackupEligible,
            IsBackedUp = info.IsBackedUp,
            AttestationObject = info.AttestationObject,
            ClientDataJson = info.ClientDataJson,
        },
    };

    private static UserPasskeyInfo InfoOf(RaftKvPasskey passkey)
    {
        var data = passkey.Data;
        return new(Base64Url.DecodeFromChars(passkey.Id), data.PublicKey, data.CreatedAt, data.SignCount, data.Transports, data.IsUserVerified,
            data.IsBackupEligible, data.IsBackedUp, data.AttestationObject, data.ClientDataJson)
        {
            Name = data.Name,
        };
    }
}
